// Package provision creates, requests, starts, stops and deletes guests.
package provision
