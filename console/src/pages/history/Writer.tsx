/** The people who wrote through cetcd, if they are known, above the etcd user or tool that did the write. */
export function Writer({ callers, client }: { callers: string[]; client: string }) {
  if (callers.length === 0) return client || '–'
  return (
    <div>
      <bdi>{callers.join(', ')}</bdi>
      {client && client !== callers.join(', ') && <div className="quiet small">{client}</div>}
    </div>
  )
}
