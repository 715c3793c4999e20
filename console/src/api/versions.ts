// Which versions an instance can go to: by an upgrade, or back by a downgrade.

type Number3 = [number, number, number]

function parse(version: string): Number3 | undefined {
  const found = /^v?(\d+)\.(\d+)\.(\d+)/.exec(version)
  return found ? [Number(found[1]), Number(found[2]), Number(found[3])] : undefined
}

/** Later than 0 where `a` is newer. */
export function compareVersions(a: string, b: string): number {
  const [left, right] = [parse(a), parse(b)]
  if (!left || !right) return a < b ? -1 : a > b ? 1 : 0
  return left[0] - right[0] || left[1] - right[1] || left[2] - right[2]
}

/** Of the versions on offer those that `current` can be upgraded to, newest first. */
export function upgradeTargets(current: string, offered: string[]): string[] {
  const now = parse(current)
  if (!now) return []
  return offered
    .filter((version) => {
      const next = parse(version)
      return next && next[0] === now[0] && next[1] - now[1] <= 1 && compareVersions(version, current) > 0
    })
    .sort((a, b) => compareVersions(b, a))
}

/** The oldest patch release that a downgrade from the next minor version can go to, by minor version. */
const OLDEST_PATCH: Record<number, number> = { 5: 26, 6: 11 }

/** Of the versions on offer those that `current` can be downgraded to, newest first. */
export function downgradeTargets(current: string, offered: string[]): string[] {
  const now = parse(current)
  if (!now) return []
  return offered
    .filter((version) => {
      const earlier = parse(version)
      if (earlier?.[0] !== now[0] || compareVersions(version, current) >= 0) return false
      const oldest = OLDEST_PATCH[earlier[1]] ?? Number.POSITIVE_INFINITY
      return earlier[1] === now[1] || (earlier[1] + 1 === now[1] && earlier[2] >= oldest)
    })
    .sort((a, b) => compareVersions(b, a))
}

/** Writes versions, newest first, with a range for each run of consecutive patches: `v3.6.2, v3.5.26 – v3.5.33`. */
export function versionRanges(versions: string[]): string {
  const runs: { oldest: string; newest: string }[] = []
  for (const version of versions) {
    const run = runs.at(-1)
    const next = version.replace(/\d+$/, (patch) => String(Number(patch) + 1))
    if (run?.oldest === next) run.oldest = version
    else runs.push({ oldest: version, newest: version })
  }
  return runs.map(({ oldest, newest }) => (oldest === newest ? oldest : `${oldest} – ${newest}`)).join(', ')
}
