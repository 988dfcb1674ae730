/**
 * Keeps unsent photos that do not fit into sessionStorage in IndexedDB, which all tabs share and which may be blocked.
 *
 * IndexedDB outlives the tab, so each photo is encrypted with its scan's `secret`, which only sessionStorage has. A page
 * on plain HTTP cannot encrypt, unless its host is localhost, and therefore stores no photo here.
 *
 * A photo's key is `[storedAt, key]` of its scan, so the photos of closed tabs can be deleted by their age.
 */

const STORE = "photos";
/** A fixed IV is safe only because each secret encrypts one photo, once. */
const CIPHER = { name: "AES-GCM", iv: new Uint8Array(12) };

/** Resolves to the database, or to null if it is unavailable. */
const database = new Promise((resolve, reject) => {
  const request = indexedDB.open("eco2");
  request.addEventListener("upgradeneeded", () => request.result.createObjectStore(STORE));
  request.addEventListener("success", () => resolve(request.result));
  request.addEventListener("error", () => reject(request.error));
}).catch(() => null);

/** Stores a scan's photo, if it can be encrypted. The scan's `secret` must be new. */
export async function writePhoto({ storedAt, key, secret, photo }) {
  const encrypted = await applyCipher("encrypt", secret, new TextEncoder().encode(photo));
  if (encrypted) await transact("readwrite", (store) => store.put(encrypted, [storedAt, key]));
}

/** Resolves to a scan's photo, or to null. */
export async function readPhoto({ storedAt, key, secret }) {
  const encrypted = await transact("readonly", (store) => store.get([storedAt, key]));
  const photo = encrypted && (await applyCipher("decrypt", secret, encrypted));
  return photo && new TextDecoder().decode(photo);
}

/** Deletes a scan's photo. */
export function deletePhoto({ storedAt, key }) {
  transact("readwrite", (store) => store.delete([storedAt, key]));
}

/** Deletes the photos that any tab has stored before a time in ms since 1970. */
export function deletePhotosBefore(time) {
  transact("readwrite", (store) => store.delete(IDBKeyRange.upperBound([time])));
}

/** Resolves to the bytes after `operation`, which is "encrypt" or "decrypt", or to null after any failure. */
async function applyCipher(operation, secret, bytes) {
  try {
    const key = await crypto.subtle.importKey("raw", new TextEncoder().encode(secret), CIPHER.name, false, [operation]);
    return await crypto.subtle[operation](CIPHER, key, bytes);
  } catch {
    return null;
  }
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
