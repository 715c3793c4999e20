// Writes a tar archive without copying the contents of its files.

const BLOCK = 512

/** Paths are ASCII, with at most 100 characters. Only the owner can read the unpacked files. */
export function tar(files: { path: string; content: Blob }[]): Blob {
  const entries = files.flatMap(({ path, content }) => [
    header(path, content.size),
    content,
    new Uint8Array((BLOCK - (content.size % BLOCK)) % BLOCK),
  ])
  return new Blob([...entries, new Uint8Array(2 * BLOCK)], { type: 'application/x-tar' })
}

function header(path: string, size: number) {
  if (path.length > 100) throw new RangeError(`the path ${path} is too long for a tar archive`)
  const block = new Uint8Array(BLOCK)
  const put = (offset: number, text: string) => block.set(new TextEncoder().encode(text), offset)
  const octal = (value: number, digits: number) => value.toString(8).padStart(digits, '0')
  put(0, path)
  put(100, octal(0o600, 7))
  put(108, octal(0, 7))
  put(116, octal(0, 7))
  // From 8 GiB on, the size takes a twelfth digit in the place of its terminator.
  put(124, octal(size, 11))
  put(136, octal(Math.floor(Date.now() / 1000), 11))
  put(148, ' '.repeat(8))
  put(156, '0')
  put(257, 'ustar')
  put(263, '00')
  const sum = block.reduce((total, byte) => total + byte, 0)
  put(148, `${octal(sum, 6)}\0`)
  return block
}
