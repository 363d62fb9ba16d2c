// Package secrets reads and writes Secrets, and approves which guests may receive them.
package secrets
