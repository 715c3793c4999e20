// A life by the typed clients for CAM and STS, which refuse an answer whose field has another type than the published one.
// They are of the SDK's release as one module, which cannot be built together with the later modules in the folder above.
package tests

import (
	"errors"
	"os"
	"testing"
	"time"

	cam "github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/cam/v20190116"
	"github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common"
	tcerr "github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common/errors"
	"github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common/profile"
	sts "github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/sts/v20180813"
)

func must[T any](answer T, err error) T {
	if err != nil {
		panic(err)
	}
	return answer
}

func codeOf[T any](answer T, err error) string {
	var refusal *tcerr.TencentCloudSDKError
	if errors.As(err, &refusal) {
		return refusal.Code
	}
	must(answer, err)
	return "OK"
}

func TestALifeByTypedClients(t *testing.T) {
	const region, denied = "ap-guangzhou", "AuthFailure.UnauthorizedOperation"
	is := func(want, got string) {
		t.Helper()
		if got != want {
			t.Fatalf("want %s, got %s", want, got)
		}
	}
	settings := profile.NewClientProfile()
	settings.HttpProfile.Scheme = "HTTP"
	settings.HttpProfile.Endpoint = os.Getenv("CETCD_TEST_ENDPOINT")
	as := func(pair *common.Credential) *cam.Client { return must(cam.NewClient(pair, region, settings)) }
	listUsers := func(client *cam.Client) string { return codeOf(client.ListUsers(cam.NewListUsersRequest())) }
	pair := common.NewCredential(os.Getenv("TENCENTCLOUD_SECRET_ID"), os.Getenv("TENCENTCLOUD_SECRET_KEY"))
	root, tokens, name := as(pair), must(sts.NewClient(pair, region, settings)), common.StringPtr("typed")

	add := cam.NewAddUserRequest()
	add.Name, add.UseApi = name, common.Uint64Ptr(1)
	made := must(root.AddUser(add)).Response
	keys := cam.NewListAccessKeysRequest()
	keys.TargetUin = made.Uin
	is(*made.SecretId, *must(root.ListAccessKeys(keys)).Response.AccessKeys[0].AccessKeyId)
	user := as(common.NewCredential(*made.SecretId, *made.SecretKey))
	is(denied, listUsers(user))

	policy := cam.NewCreatePolicyRequest()
	policy.PolicyName = name
	policy.PolicyDocument = common.StringPtr(`{"version":"2.0","statement":{"effect":"allow","action":"cam:ListUsers","resource":"*"}}`)
	attach := cam.NewAttachUserPolicyRequest()
	attach.PolicyId, attach.AttachUin = must(root.CreatePolicy(policy)).Response.PolicyId, made.Uin
	must(root.AttachUserPolicy(attach))
	is("OK", listUsers(user))
	is("OK", codeOf(root.ListPolicies(cam.NewListPoliciesRequest())))
	is(denied, codeOf(user.ListPolicies(cam.NewListPoliciesRequest())))

	account := "qcs::cam::uin/" + os.Getenv("CETCD_TEST_ACCOUNT")
	role := cam.NewCreateRoleRequest()
	role.RoleName = name
	role.PolicyDocument = common.StringPtr(`{"version":"2.0","statement":{"effect":"allow","action":"name/sts:AssumeRole","principal":{"qcs":"` + account + `:root"}}}`)
	grant := cam.NewAttachRolePolicyRequest()
	grant.PolicyId, grant.AttachRoleId = attach.PolicyId, must(root.CreateRole(role)).Response.RoleId
	must(root.AttachRolePolicy(grant))
	session := func(seconds uint64) *cam.Client {
		assume := sts.NewAssumeRoleRequest()
		assume.RoleArn, assume.RoleSessionName, assume.DurationSeconds = common.StringPtr(account+":roleName/"+*name), name, &seconds
		taken := must(tokens.AssumeRole(assume)).Response.Credentials
		return as(common.NewTokenCredential(*taken.TmpSecretId, *taken.TmpSecretKey, *taken.Token))
	}
	long, short := session(600), session(1)
	is("OK", listUsers(long))
	is(denied, codeOf(long.ListPolicies(cam.NewListPoliciesRequest())))
	for end := time.Now().Add(10 * time.Second); listUsers(short) == "OK" && time.Now().Before(end); {
		time.Sleep(200 * time.Millisecond)
	}
	is("AuthFailure.TokenFailure", listUsers(short))

	remove := cam.NewDeleteUserRequest()
	remove.Name, remove.Force = name, common.Uint64Ptr(1)
	must(root.DeleteUser(remove))
	is("AuthFailure.SecretIdNotFound", listUsers(user))
}
