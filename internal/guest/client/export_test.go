package client

// KeepAlive exports the keepalive interval to tests.
const KeepAlive = keepAlive
