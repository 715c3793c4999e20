module cetcd.local/tests

go 1.21

require github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/common v1.3.166

require github.com/tencentcloud/tencentcloud-sdk-go/tencentcloud/sts v1.1.11
