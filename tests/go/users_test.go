// A life of users, policies and roles by the SDK's own client for any service. The folder cam has one by typed clients.
package tests

import (
	"encoding/json"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common"
	tcerr "github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common/errors"
	tchttp "github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common/http"
	"github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common/profile"
)

type fields map[string]interface{}

var versions = map[string]string{"cam": "2019-01-16", "sts": "2018-08-13", "cetcd": "2022-03-25"}

type caller struct{ *common.Client }

func as(pair common.CredentialIface) caller {
	settings := profile.NewClientProfile()
	settings.HttpProfile.Scheme = "HTTP"
	settings.HttpProfile.Endpoint = os.Getenv("CETCD_TEST_ENDPOINT")
	return caller{common.NewCommonClient(pair, "ap-guangzhou", settings)}
}

// call answers with what stands under Response, or with the code of the refusal.
func (c caller) call(t *testing.T, service, action string, parameters fields) (fields, string) {
	t.Helper()
	request := tchttp.NewCommonRequest(service, versions[service], action)
	if err := request.SetActionParameters(map[string]interface{}(parameters)); err != nil {
		t.Fatal(err)
	}
	response := tchttp.NewCommonResponse()
	err := c.Send(request, response)
	var refusal *tcerr.TencentCloudSDKError
	if errors.As(err, &refusal) {
		return nil, refusal.Code
	}
	if err != nil {
		t.Fatalf("%s: %v", action, err)
	}
	var answer struct{ Response fields }
	if err := json.Unmarshal(response.GetBody(), &answer); err != nil {
		t.Fatal(err)
	}
	return answer.Response, "OK"
}

func (c caller) is(t *testing.T, code, service, action string, parameters fields) fields {
	t.Helper()
	answer, got := c.call(t, service, action, parameters)
	if got != code {
		t.Fatalf("%s: want %s, got %s", action, code, got)
	}
	return answer
}

func TestALifeOfUsersAndRoles(t *testing.T) {
	const denied, reader = "UnauthorizedOperation.CamNoAuth", 102
	root := as(common.NewCredential(os.Getenv("TENCENTCLOUD_SECRET_ID"), os.Getenv("TENCENTCLOUD_SECRET_KEY")))
	made := root.is(t, "OK", "cam", "AddUser", fields{"Name": "gopher", "UseApi": 1})
	user := as(common.NewCredential(made["SecretId"].(string), made["SecretKey"].(string)))
	user.is(t, denied, "cetcd", "DescribeEtcdInstances", fields{})
	root.is(t, "OK", "cam", "AttachUserPolicy", fields{"PolicyId": reader, "AttachUin": made["Uin"]})
	user.is(t, "OK", "cetcd", "DescribeEtcdInstances", fields{})
	user.is(t, "AuthFailure.UnauthorizedOperation", "cam", "ListUsers", fields{})

	who := user.is(t, "OK", "sts", "GetCallerIdentity", fields{})
	trust := `{"version":"2.0","statement":{"effect":"allow","action":"name/sts:AssumeRole","principal":{"qcs":"qcs::cam::uin/` +
		who["AccountId"].(string) + `:root"}}}`
	root.is(t, "OK", "cam", "CreateRole", fields{"RoleName": "gophers", "PolicyDocument": trust})
	root.is(t, "OK", "cam", "AttachRolePolicy", fields{"PolicyId": reader, "AttachRoleName": "gophers"})
	role := fields{"RoleArn": "qcs::cam::uin/" + who["AccountId"].(string) + ":roleName/gophers", "RoleSessionName": "burrow", "DurationSeconds": 600}
	user.is(t, "AuthFailure.UnauthorizedOperation", "sts", "AssumeRole", role)
	take := func() caller {
		taken := root.is(t, "OK", "sts", "AssumeRole", role)["Credentials"].(map[string]interface{})
		return as(common.NewTokenCredential(taken["TmpSecretId"].(string), taken["TmpSecretKey"].(string), taken["Token"].(string)))
	}
	session := take()
	session.is(t, "OK", "cetcd", "DescribeEtcdInstances", fields{})
	session.is(t, "AuthFailure.UnauthorizedOperation", "cetcd", "DeleteEtcdInstance", fields{"InstanceId": "etcd-abcd1234"})
	role["DurationSeconds"] = 1
	short := take()
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(200 * time.Millisecond) {
		if _, code := short.call(t, "cetcd", "DescribeEtcdInstances", fields{}); code == "AuthFailure.TokenFailure" {
			break
		}
		if time.Now().After(end) {
			t.Fatal("the session does not end")
		}
	}
	root.is(t, "OK", "cam", "DeleteRole", fields{"RoleName": "gophers"})
	root.is(t, "OK", "cam", "DeleteUser", fields{"Name": "gopher", "Force": 1})
}
