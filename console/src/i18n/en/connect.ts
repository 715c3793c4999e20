// The Connect tab: addresses, allowed networks and issued certificates.

export const connect = {
  'address.title': 'Address',
  'address.local': 'Only on the server',
  'address.private': 'Private address',
  'address.public': 'Public address',
  'address.inSnippets': 'Address to use',
  'address.outOfReach':
    'This address works only on the server. To connect from this machine, open the instance to your network.',

  'networks.title': 'Allowed networks',
  'networks.none':
    'This instance has no public address. It gets one when you open it to a network, which can be a private one.',
  'networks.open': 'Open to a network',
  'networks.edit': 'Edit networks',
  'networks.submit': 'Allow these networks',
  'networks.hint': 'Enter one CIDR block or IP address on each line, such as `10.0.0.0/8` or `203.0.113.7`.',
  'networks.everyone': 'A /0 network allows connections from every address.',
  'networks.removed': 'Clients that are no longer allowed will be disconnected immediately.',
  'networks.restarts': 'Members restart one at a time to update the addresses that they advertise.',
  'networks.opening': 'The public address is being opened.',
  'networks.down': 'The public address is not open: {reason}',
  'networks.close': 'Close public address',
  'networks.closeHint':
    'All clients of the public address will be disconnected. If you open it again, it may get a different port.',

  'certificates.title': 'Issued certificates',
  'certificates.none':
    'No certificates have been issued. Give each application its own, so that you can revoke it separately.',
  'certificates.notReady': 'The certificates are still being created. Try again in a moment.',
  'certificates.issue': 'Issue certificate',
  'certificates.issued': 'Certificate issued',
  'certificates.once': 'Download the files before you close this dialog. cetcd does not store the private key.',
  'certificates.user': 'etcd user',
  'certificates.userHint':
    'Leave empty if the client signs in with a password. While authentication is off, every certificate has full access.',
  'certificates.noUser': 'No user',
  'certificates.days': 'Validity (days)',
  'certificates.serial': 'Serial number',
  'certificates.issuedAt': 'Issued',
  'certificates.issuedBy': 'Issued by',
  'certificates.expires': 'Expires',
  'certificates.revoke': 'Revoke',
  'certificates.revokeOf': 'Revoke certificate {name}',
  'certificates.revokeHint':
    'Members will reject this certificate. This cannot be undone. All client connections to the endpoint are closed once, and other clients reconnect.',
  'certificate.valid': 'Valid',
  'certificate.revoking': 'Revoking',
  'certificate.revoked': 'Revoked',
  'certificate.expired': 'Expired',
  'certificate.withdrawn': 'CA replaced',

  'grant.title': 'Give an application access',
  'grant.name': 'Application name',
  'grant.nameHint': 'The name of its etcd user and role. If they exist, they keep their other roles and permissions.',
  'grant.read': 'Prefixes to read',
  'grant.write': 'Prefixes to read and write',
  'grant.prefixHint': 'One on each line.',
  'grant.lockouts':
    'Authentication is off, so every certificate has full access. Turning it on limits clients to their roles, and can lock out:',
  'grant.certificates': 'Clients of these certificates, which name no user with a role: {certificates}',
  'grant.certificatesUnknown': 'Clients of issued certificates, which could not be listed',
  'grant.ownCa': 'Clients of certificates that you issued from your own CA, which cetcd cannot list',
  'grant.gateway':
    'Clients of the JSON gateway, such as Patroni, unless they have a password and a certificate without a user',
  'grant.connected': 'Clients that are connected now, with unknown certificates: {addresses}',
  'grant.connectedUnknown': 'Clients that are connected now, which could not be listed',
  'grant.enable': 'Turn on authentication',
  'grant.later': 'Leave it off for now. The application has full access until I turn it on.',
  'grant.bypass':
    'etcd {version} has a known bug that lets users bypass their permissions. It is fixed in {fixed}. {advice}',
  'grant.acceptBypass': 'Accept the risk of this version',
  'grant.keepCertificates': 'Keep the existing certificates with this name, and give them this access',
  'grant.password': 'Password for root',
  'grant.passwordHint':
    'Optional. Without one, root keeps its password or gets a random one. Its certificate keeps working.',
  'grant.submit': 'Grant access',
  'grant.done': 'Access granted',
  'grant.otherRoles': 'The user also keeps these roles: {roles}',
  'grant.enabling': 'The certificate has full access until authentication is on. Turning it on:',
  'grant.authOff':
    'Authentication is off, so this certificate can read, write and delete every key. Turn it on in the configuration.',
  'grant.authUnknown':
    'It is unknown whether authentication is on. While it is off, this certificate can read, write and delete every key.',
}
