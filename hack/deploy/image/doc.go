// Package image builds the container image as an OCI layout. The image contains only the static
// binaries, the CA certificates that browsers trust, and the system files that define two users.
// The build is reproducible and requires no container engine or base image.
package image
