// Package ratelimit tests the server, its controllers and real guests against the reference PDS
// with its rate limits enabled.
package ratelimit
