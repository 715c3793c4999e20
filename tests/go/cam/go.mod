module cetcd.local/cam

go 1.27.0

// Later releases of this module do not contain the clients.
require github.com/tencentcloud/tencentcloud-sdk-go v1.0.162
