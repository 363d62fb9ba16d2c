// Package decoders checks that the bytes of another party cost a bounded multiple of their size in memory.
// Add a row to its table for each new decoder of such bytes.
package decoders
