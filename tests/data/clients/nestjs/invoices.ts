export async function writeInvoice(order: unknown) {
  console.log(`attempt ${Date.now()} ${order}`);
  if (order === "failing") {
    throw new Error("the accounting system is unavailable");
  }
}
