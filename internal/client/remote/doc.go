// Package remote reaches the API and the guests of a standalone service through one SSH login to its machine.
//
// A [Tunnel] runs the system's ssh, which starts the plugin on the server. That plugin calls [Serve], which prints a
// greeting and then speaks HTTP/2 on its standard input and output. It passes ordinary requests to the API with its own
// credentials, and answers CONNECT with a TCP connection. Plugins of different releases meet here, so the command, the
// greeting and the headers must stay compatible.
//
// A forwarded port would be simpler, but it would be open to other local users, and would require the kubeconfig on the
// user's computer.
package remote

// Command is the plugin's subcommand that calls [Serve].
const Command = "serve-stdio"

// APIServer is the URL of the API for a client whose transport is a [Tunnel].
const APIServer = "http://server.invalid"

const (
	// greeting ends the output of the shell's start files.
	greeting = "kubectl-infra serves HTTP/2\n"
	// stepHeader marks a response whose body is the message of an [Error].
	stepHeader = "Infra-Failed-Step"
	// maxMessage limits the messages of ssh and of the server, in bytes.
	maxMessage = 2000
)
