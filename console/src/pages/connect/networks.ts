/** Splits a typed or pasted list of networks. Commas, semicolons, spaces and invisible characters separate them. */
export function parseNetworks(text: string): string[] {
  return [...new Set(text.split(/[\s\p{Cf},;，；、]+/u).filter(Boolean))]
}

export function allowsEveryone(networks: string[]): boolean {
  return networks.some((network) => network.endsWith('/0'))
}
