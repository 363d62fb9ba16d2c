package providertest

import "errors"

// errCrash ends the work as the end of the process does.
var errCrash = errors.New("crash")

// CrashAfter makes a hook that ends the work after so many steps, and what runs an order with
// it: that tells whether there were as many. It is for a Harness's Cut.
func CrashAfter(steps int) (step func(string), run func(order func() error) (crashed bool, err error)) {
	step = func(string) {
		if steps--; steps < 0 {
			panic(errCrash)
		}
	}
	run = func(order func() error) (crashed bool, err error) {
		defer func() {
			if r := recover(); r != nil {
				if r != errCrash { //nolint:errorlint // it is this very value
					panic(r)
				}
				crashed = true
			}
		}()
		return false, order()
	}
	return step, run
}
