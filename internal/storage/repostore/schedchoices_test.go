package repostore

import (
	"math/rand/v2"
	"time"
)

// choices holds the list of numbers that determines a schedule. A new schedule draws the
// numbers from a seed and records them. A replayed schedule reads them from the list, and uses 0
// when the list ends. Smaller numbers and shorter lists give simpler schedules.
type choices struct {
	rng    *rand.Rand // nil when replaying
	replay []int
	made   []int
}

func seeded(seed uint64) *choices { return &choices{rng: rand.New(rand.NewPCG(seed, 17))} }

func replayed(list []int) *choices { return &choices{replay: list} }

// pick returns a number from 0 to n-1.
func (c *choices) pick(n int) int {
	v := 0
	switch {
	case c.rng != nil:
		v = c.rng.IntN(n)
	case len(c.made) < len(c.replay):
		v = min(c.replay[len(c.made)], n-1)
	}
	c.made = append(c.made, v)
	return v
}

// shrink searches for a simpler list of choices for which the schedule still fails. The search has
// a time limit.
func shrink(list []int, fails func([]int) bool, atMost time.Duration) []int {
	end := time.Now().Add(atMost)
	try := func(candidate []int) bool {
		if time.Now().After(end) || !fails(candidate) {
			return false
		}
		list = candidate
		return true
	}
	for again := true; again && time.Now().Before(end); {
		again = false
		for size := len(list) / 2; size > 0; size /= 2 {
			for at := len(list) - size; at >= 0; at -= size {
				if at+size > len(list) {
					continue
				}
				without := append(append([]int(nil), list[:at]...), list[at+size:]...)
				again = try(without) || again
			}
		}
		for i := range list {
			for _, v := range []int{0, list[i] / 2, list[i] - 1} {
				if v >= 0 && v < list[i] {
					smaller := append([]int(nil), list...)
					smaller[i] = v
					if try(smaller) {
						again = true
						break
					}
				}
			}
		}
	}
	return list
}
