import { ClusterUsers } from './ClusterUsers'

export function Access() {
  return (
    <div className="stack">
      <ClusterUsers />
    </div>
  )
}
