// Package offerings finds the accounts that could host a guest, and reads what they offer from their PDSes.
package offerings
