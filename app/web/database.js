/**
 * Keeps unsent photos that do not fit into sessionStorage in IndexedDB, which all tabs share and which may be blocked.
 *
 * A photo's key is `[storedAt, key]` of its scan, so the photos of closed tabs can be deleted by their age.
 */

const STORE = "photos";

/** Resolves to the database, or to null if it is unavailable. */
const database = new Promise((resolve, reject) => {
  const request = indexedDB.open("eco2");
  request.addEventListener("upgradeneeded", () => request.result.createObjectStore(STORE));
  request.addEventListener("success", () => resolve(request.result));
  request.addEventListener("error", () => reject(request.error));
}).catch(() => null);

/** Stores a scan's photo. */
export function writePhoto({ storedAt, key, photo }) {
  transact("readwrite", (store) => store.put(photo, [storedAt, key]));
}

/** Resolves to a scan's photo, or to null. */
export function readPhoto({ storedAt, key }) {
  return transact("readonly", (store) => store.get([storedAt, key]));
}

/** Deletes a scan's photo. */
export function deletePhoto({ storedAt, key }) {
  transact("readwrite", (store) => store.delete([storedAt, key]));
}

/** Deletes the photos that any tab has stored before a time in ms since 1970. */
export function deletePhotosBefore(time) {
  transact("readwrite", (store) => store.delete(IDBKeyRange.upperBound([time])));
}

/** Resolves to the result of the request that `makeRequest(store)` returns, or to null after any failure. */
async function transact(mode, makeRequest) {
  try {
    const transaction = (await database).transaction(STORE, mode);
    const request = makeRequest(transaction.objectStore(STORE));
    await new Promise((resolve) => ["complete", "abort"].forEach((name) => transaction.addEventListener(name, resolve)));
    return request.result ?? null;
  } catch {
    return null;
  }
}
