package qemu

// Scope lets a test run the command under a real systemd.
var Scope = scope
