// “连接”页：连接地址、允许的网段和已签发的证书。

import type { connect as en } from '../en/connect'

export const connect: Record<keyof typeof en, string> = {
  'address.title': '连接地址',
  'address.local': '仅限服务器本机',
  'address.private': '内网地址',
  'address.public': '公网地址',
  'address.inSnippets': '使用的地址',
  'address.outOfReach': '此地址只能在服务器本机使用。如需从当前机器连接，请向您所在的网段开放此实例。',

  'networks.title': '允许的网段',
  'networks.none': '此实例没有公网地址。向某个网段（也可以是内网网段）开放后，即可获得公网地址。',
  'networks.open': '向网段开放',
  'networks.edit': '修改网段',
  'networks.submit': '允许这些网段',
  'networks.hint': '每行填写一个 CIDR 网段或 IP 地址，例如 `10.0.0.0/8` 或 `203.0.113.7`。',
  'networks.everyone': '/0 网段会允许来自任何地址的连接。',
  'networks.removed': '不再被允许的客户端将立即断开连接。',
  'networks.restarts': '成员会逐个重启，以更新其对外公布的地址。',
  'networks.opening': '正在开放公网地址。',
  'networks.down': '公网地址未开放：{reason}',
  'networks.close': '关闭公网地址',
  'networks.closeHint': '使用公网地址的客户端将全部断开连接。再次开放时，端口可能会改变。',

  'certificates.title': '已签发的证书',
  'certificates.none': '尚未签发证书。建议为每个应用单独签发证书，以便分别吊销。',
  'certificates.notReady': '证书仍在生成中，请稍后重试。',
  'certificates.issue': '签发证书',
  'certificates.issued': '证书已签发',
  'certificates.once': '请在关闭此对话框之前下载文件。cetcd 不会保存私钥。',
  'certificates.user': 'etcd 用户',
  'certificates.userHint': '若客户端使用密码登录，请留空。未开启身份认证时，任何证书都拥有全部权限。',
  'certificates.noUser': '未指定用户',
  'certificates.days': '有效期（天）',
  'certificates.serial': '序列号',
  'certificates.issuedAt': '签发时间',
  'certificates.expires': '到期时间',
  'certificates.revoke': '吊销',
  'certificates.revokeOf': '吊销证书 {name}',
  'certificates.revokeHint':
    '成员将拒绝此证书，且无法撤销此操作。入口上的所有客户端连接会断开一次，其他客户端会自动重连。',
  'certificate.valid': '有效',
  'certificate.revoking': '吊销中',
  'certificate.revoked': '已吊销',
  'certificate.expired': '已过期',
  'certificate.withdrawn': 'CA 已更换',
}
