// 外部集群。

import type { external as en } from '../en/external'

export const external: Record<keyof typeof en, string> = {
  'external.alarm': '告警',
  'external.asUser': '用户 {user}',
  'external.attach': '接入现有集群',
  'external.warnings': '此集群的注意事项',
  'external.attachHint': 'cetcd 会监控并备份在别处运行的集群。它不会修复该集群，只在你提出请求时才进行变更。',
  'external.caCert': 'CA 证书（PEM，使用 https 时必填）',
  'external.caUntil': 'CA 有效期至 {date}',
  'external.cert': '客户端证书（PEM）',
  'external.certUntil': '客户端证书有效期至 {date}',
  'external.compactHint':
    '压缩后将无法再读取或监听当前版本之前的历史版本，且无法撤销。Kubernetes 会自行压缩它的 etcd。',
  'external.connection': '地址与凭证',
  'external.defragmentHint': '成员在整理期间无法提供服务，并且需要足以容纳一份数据副本的磁盘空间。Leader 最后整理。',
  'external.detach': '解除接入',
  'external.detachHint': '集群保持原样继续运行。cetcd 将停止监控和备份，并删除已保存的凭证。',
  'external.detachTitle': '解除接入 {name}？',
  'external.disarmHint':
    '请先排除原因。只要数据库仍超出配额，NOSPACE 就会再次触发。解除 CORRUPT 后，数据不一致的成员会重新为客户端提供服务。',
  'external.endpoints': '客户端 URL',
  'external.endpointsHint': '最好为每个成员各填一个，例如 https://10.0.0.11:2379。也可以填写负载均衡器的地址。',
  'external.key': '客户端私钥（PEM）',
  'external.label': '外部集群，不会自动修复',
  'external.newCluster': '接受 ID 不同或修订版本更低的重建集群',
  'external.newClusterKeys': '你此前允许的键访问权限将被关闭，之后可以重新允许。',
  'external.onRequest': '仅按请求执行',
  'external.password': '密码',
  'external.replaceHint': '请填写全部凭证，包括未变更的部分。新凭证通过检查后才会替换已保存的凭证。',
  'external.sameCluster': '必须是同一个集群（{id}）',
  'external.submit': '接入',
  'external.user': 'etcd 用户',
  'external.userHint': '仅在开启认证时填写，该用户须具有 root 角色。',

  'autoDefrag.title': '自动碎片整理',
  'autoDefrag.hint':
    '在维护时段内，cetcd 会逐个整理碎片过多的成员，并事先转移 Leader。成员在整理期间无法提供服务，并且需要足以容纳一份数据副本的磁盘空间。只有集群至少有三个成员、全部健康且有近期快照时才会开始。',
  'autoDefrag.window': '每天 {window}',
  'autoDefrag.defaultWindow': '在服务器默认的维护时段内进行',
  'autoDefrag.newCluster': '自动碎片整理将被关闭。',

  'keyAccess.title': '键的访问权限',
  'keyAccess.hint': '浏览键和历史需要读取权限，编辑和撤销需要写入权限。此设置对策略允许这些操作的所有用户生效。',
  'keyAccess.default': '服务器默认值（通常不允许访问）',
  'keyAccess.off': '不允许访问',
  'keyAccess.read': '只读',
  'keyAccess.write': '读写',
  'keyAccess.fullControl': '对 Kubernetes 集群的 etcd 拥有写入权限，等同于完全控制该集群。',
  'keyAccess.limited': '服务配置 `console.keys` 允许的权限低于你的选择。',
}
