// 移交实例。

import type { release as en } from '../en/release'

export const release: Record<keyof typeof en, string> = {
  'release.dialog': '移交 {name}？',
  'release.download': '下载文件',
  'release.files': '请先下载文件，其中包含未加密的快照和私钥。后续步骤见 README.md。',
  'release.hint': '成员脱离 cetcd 后继续运行。你将获得快照、证书，以及 systemd 单元或 Kubernetes 清单。',
  'release.protected': '请先关闭删除保护，再移交此实例。',
  'release.stopped': '下载已停止，实例没有任何变化。你可以重新下载。',
  'release.saved': '{file} 已保存，并且可以解压',
  'release.start': '移交实例',
  'release.title': '移出 cetcd',
  'release.warning': 'cetcd 将不再重启、监控或备份这些成员，也不再续期其证书。此操作无法撤销。',
}
