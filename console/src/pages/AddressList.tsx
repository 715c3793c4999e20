import { useT } from '../i18n'
import { Copyable } from '../ui/Copy'
import type { Address } from './addresses'

/** Each address with a note on where it works. */
export function AddressList({ addresses }: { addresses: Address[] }) {
  const t = useT()
  return (
    <ul className="addresses">
      {addresses.map(({ kind, url, isLocal }) => (
        <li key={kind} data-address={kind}>
          <Copyable text={url} />
          <span className="quiet small">
            {t(kind === 'public' ? 'address.public' : isLocal ? 'address.local' : 'address.private')}
          </span>
        </li>
      ))}
    </ul>
  )
}
