//go:build race

package repostore

// raceDetector is true if the race detector is enabled. It slows tests down about tenfold, so some
// tests do fewer repetitions.
const raceDetector = true
