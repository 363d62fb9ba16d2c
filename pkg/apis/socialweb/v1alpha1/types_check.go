package v1alpha1

// Check tests whether a service in a guest works. Its fields have the same meanings as in a Kubernetes
// readiness probe. Specify exactly one of exec, httpGet and tcpSocket.
type Check struct {
	// contract names the contract whose guest is checked. It is required in a deployment, and ignored
	// in a ComputeContract.
	// +optional
	Contract string `json:"contract,omitempty"`
	// exec runs a command as root. The check passes if the exit code is 0.
	// +optional
	Exec *ExecCheck `json:"exec,omitempty"`
	// httpGet sends a request. The check passes if the status is 200 to 399. It follows up to ten
	// redirects to the same host and port.
	// +optional
	HTTPGet *HTTPGetCheck `json:"httpGet,omitempty"`
	// tcpSocket opens a connection. The check passes if the port accepts it.
	// +optional
	TCPSocket *TCPSocketCheck `json:"tcpSocket,omitempty"`
	// initialDelaySeconds is how long to wait before the first attempt, at most 300.
	// +optional
	InitialDelaySeconds int32 `json:"initialDelaySeconds,omitempty"`
	// periodSeconds is the interval between attempts, at most 86400. The default is 30. Until the check
	// first passes, it runs every second.
	// +optional
	PeriodSeconds int32 `json:"periodSeconds,omitempty"`
	// timeoutSeconds is how long an attempt may take, at most 60. The default is 5.
	// +optional
	TimeoutSeconds int32 `json:"timeoutSeconds,omitempty"`
	// successThreshold is the number of consecutive successes after which the check passes, at most
	// 100. The default is 1.
	// +optional
	SuccessThreshold int32 `json:"successThreshold,omitempty"`
	// failureThreshold is the number of consecutive failures after which the check fails, at most 100.
	// The default is 3.
	// +optional
	FailureThreshold int32 `json:"failureThreshold,omitempty"`
}

// ExecCheck is a command that runs in the guest.
type ExecCheck struct {
	// command is the program and its arguments. No shell interprets them.
	// +required
	// +listType=atomic
	Command []string `json:"command"`
}

// HTTPGetCheck is an HTTP request to the guest's loopback interface.
type HTTPGetCheck struct {
	// port is the TCP port, 1 to 65535. It does not have to be declared in the contract's ports.
	// +required
	Port int32 `json:"port"`
	// path is the path and the query of the request. The default is /.
	// +optional
	Path string `json:"path,omitempty"`
	// scheme is HTTP (the default) or HTTPS. The certificate is not verified.
	// +optional
	Scheme string `json:"scheme,omitempty"`
	// httpHeaders lists additional headers, such as Host.
	// +optional
	// +listType=atomic
	HTTPHeaders []HTTPHeader `json:"httpHeaders,omitempty"`
}

// HTTPHeader is a header of an HTTP request.
type HTTPHeader struct {
	// name of the header.
	// +required
	Name string `json:"name"`
	// value of the header.
	// +required
	Value string `json:"value"`
}

// TCPSocketCheck is a connection to the guest's loopback interface.
type TCPSocketCheck struct {
	// port is the TCP port, 1 to 65535. It does not have to be declared in the contract's ports.
	// +required
	Port int32 `json:"port"`
}
