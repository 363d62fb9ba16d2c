package pdsnet

// MaxConns is the maximum number of concurrent connections to a host.
const MaxConns = maxConns
