// Written by `make console` from `cetcd api schema`: what this page knows of the API. Do not edit.

/** The version of each service. */
export const VERSIONS = {
  cetcd: '2022-03-25',
  cam: '2019-01-16',
  sts: '2018-08-13',
} as const

export type Service = keyof typeof VERSIONS

/** The service of an action, where it is not cetcd. */
export const SERVICE_OF: Record<string, Service | undefined> = {
  AddUser: 'cam',
  AddUserToGroup: 'cam',
  AttachGroupPolicy: 'cam',
  AttachRolePolicy: 'cam',
  AttachUserPolicy: 'cam',
  CreateAccessKey: 'cam',
  CreateGroup: 'cam',
  CreatePolicy: 'cam',
  CreateRole: 'cam',
  DeleteAccessKey: 'cam',
  DeleteGroup: 'cam',
  DeletePolicy: 'cam',
  DeleteRole: 'cam',
  DeleteUser: 'cam',
  DescribeRoleList: 'cam',
  DetachGroupPolicy: 'cam',
  DetachRolePolicy: 'cam',
  DetachUserPolicy: 'cam',
  GetGroup: 'cam',
  GetPolicy: 'cam',
  GetRole: 'cam',
  GetSecurityLastUsed: 'cam',
  GetUser: 'cam',
  ListAccessKeys: 'cam',
  ListAttachedGroupPolicies: 'cam',
  ListAttachedRolePolicies: 'cam',
  ListAttachedUserPolicies: 'cam',
  ListEntitiesForPolicy: 'cam',
  ListGroups: 'cam',
  ListGroupsForUser: 'cam',
  ListPolicies: 'cam',
  ListPolicyProblems: 'cam',
  ListUsers: 'cam',
  ListUsersForGroup: 'cam',
  RemoveUserFromGroup: 'cam',
  TestUserAccess: 'cam',
  UpdateAccessKey: 'cam',
  UpdateAssumeRolePolicy: 'cam',
  UpdatePolicy: 'cam',
  UpdateUser: 'cam',
  AssumeRole: 'sts',
  AssumeRoleWithWebIdentity: 'sts',
  GetCallerIdentity: 'sts',
  GetFederationToken: 'sts',
}
