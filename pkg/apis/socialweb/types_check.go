package socialweb

// Check tests whether a service in a guest works. Its fields have the same meanings as in a Kubernetes
// readiness probe. Specify exactly one of exec, httpGet and tcpSocket.
type Check struct {
	// contract names the contract whose guest is checked. It is required in a deployment, and ignored
	// in a ComputeContract.
	Contract string
	// exec runs a command as root. The check passes if the exit code is 0.
	Exec *ExecCheck
	// httpGet sends a request. The check passes if the status is 200 to 399. It follows up to ten
	// redirects to the same host and port.
	HTTPGet *HTTPGetCheck
	// tcpSocket opens a connection. The check passes if the port accepts it.
	TCPSocket *TCPSocketCheck
	// initialDelaySeconds is how long to wait before the first attempt, at most 300.
	InitialDelaySeconds int32
	// periodSeconds is the interval between attempts, at most 86400. The default is 30. Until the check
	// first passes, it runs every second.
	PeriodSeconds int32
	// timeoutSeconds is how long an attempt may take, at most 60. The default is 5.
	TimeoutSeconds int32
	// successThreshold is the number of consecutive successes after which the check passes, at most
	// 100. The default is 1.
	SuccessThreshold int32
	// failureThreshold is the number of consecutive failures after which the check fails, at most 100.
	// The default is 3.
	FailureThreshold int32
}

// ExecCheck is a command that runs in the guest.
type ExecCheck struct {
	// command is the program and its arguments. No shell interprets them.
	Command []string
}

// HTTPGetCheck is an HTTP request to the guest's loopback interface.
type HTTPGetCheck struct {
	// port is the TCP port, 1 to 65535. It does not have to be declared in the contract's ports.
	Port int32
	// path is the path and the query of the request. The default is /.
	Path string
	// scheme is HTTP (the default) or HTTPS. The certificate is not verified.
	Scheme string
	// httpHeaders lists additional headers, such as Host.
	HTTPHeaders []HTTPHeader
}

// HTTPHeader is a header of an HTTP request.
type HTTPHeader struct {
	// name of the header.
	Name string
	// value of the header.
	Value string
}

// TCPSocketCheck is a connection to the guest's loopback interface.
type TCPSocketCheck struct {
	// port is the TCP port, 1 to 65535. It does not have to be declared in the contract's ports.
	Port int32
}
