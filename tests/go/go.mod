module cetcd.local/tests

go 1.27.0

require (
	github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common v1.3.244
	github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/sts v1.1.11
)
