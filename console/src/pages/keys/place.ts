// The user's place among the keys of each instance. It lasts as long as the browser's tab.

import { currentSession } from '../../session'

export interface Place {
  search: { prefix?: string; contains?: string; key?: string }
  /** Whether a folder is open, for the folders that were opened or closed. */
  folders: Record<string, boolean>
}

const known = new Map<string, Place>()
const nameOf = (id: string) => `cetcd.place.${currentSession()?.secretId}.${id}`

export function placeOf(id: string): Place {
  const empty = { search: {}, folders: {} }
  try {
    return known.get(nameOf(id)) ?? { ...empty, ...JSON.parse(sessionStorage.getItem(nameOf(id)) ?? '{}') }
  } catch {
    return empty
  }
}

export function savePlace(id: string, change: Partial<Place>): void {
  const place = { ...placeOf(id), ...change }
  known.set(nameOf(id), place)
  try {
    sessionStorage.setItem(nameOf(id), JSON.stringify(place))
  } catch {
    // Without storage, the place lasts until the page is reloaded.
  }
}
