package qemu

// Scope exports scope, so that a test can run the resulting command under a real systemd.
var Scope = scope
