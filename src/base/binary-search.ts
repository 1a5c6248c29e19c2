/**
 * Returns the first index in [0, length) for which `holds` is true, as it must be for all later
 * ones, or `length` if there is none.
 */
export function binarySearch(length: number, holds: (index: number) => boolean): number {
  let low = 0
  let high = length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(middle)) high = middle
    else low = middle + 1
  }
  return low
}
