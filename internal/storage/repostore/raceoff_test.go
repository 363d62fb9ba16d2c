//go:build !race

package repostore

const raceDetector = false
