// A login elsewhere by the SDK's typed client for STS. tests/python/test_logins.py makes the role and brings the token.
package tests

import (
	"os"
	"strings"
	"testing"

	"github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common"
	sts "github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/sts/v20180813"
)

func TestATokenOfAProviderTakesOnARole(t *testing.T) {
	token := os.Getenv("CETCD_TEST_TOKEN")
	if token == "" {
		t.Skip("no provider gave a token")
	}
	request := sts.NewAssumeRoleWithWebIdentityRequest()
	request.SetSkipSign(true)
	request.ProviderId, request.WebIdentityToken = common.StringPtr("ci"), &token
	request.RoleArn, request.RoleSessionName = common.StringPtr(os.Getenv("CETCD_TEST_ROLE")), common.StringPtr("go-job")
	stranger := sts.Client{Client: *as(common.NewCredential("", "")).Client}
	answer, err := stranger.AssumeRoleWithWebIdentity(request)
	if err != nil {
		t.Fatal(err)
	}
	taken := answer.Response.Credentials
	job := as(common.NewTokenCredential(*taken.TmpSecretId, *taken.TmpSecretKey, *taken.Token))
	job.is(t, "OK", "cetcd", "DescribeEtcdInstances", fields{})
	job.is(t, "AuthFailure.UnauthorizedOperation", "cetcd", "DeleteEtcdInstance", fields{"InstanceId": "etcd-abcd1234"})
	who, err := (&sts.Client{Client: *job.Client}).GetCallerIdentity(nil)
	if err != nil || !strings.HasSuffix(*who.Response.UserId, ":go-job") {
		t.Fatal(who.ToJsonString(), err)
	}
}
