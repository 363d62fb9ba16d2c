package providertest

import "errors"

// errCrash simulates a crash of the process.
var errCrash = errors.New("crash")

// CrashAfter helps to implement Harness.Interrupt. The provider calls step after each durable change, and
// step panics after the given number of calls. run makes a provider call and reports whether it crashed.
func CrashAfter(steps int) (step func(string), run func(call func() error) (crashed bool, err error)) {
	step = func(string) {
		if steps--; steps < 0 {
			panic(errCrash)
		}
	}
	run = func(call func() error) (crashed bool, err error) {
		defer func() {
			if r := recover(); r != nil {
				if r != errCrash { //nolint:errorlint // the panic value is never wrapped
					panic(r)
				}
				crashed = true
			}
		}()
		return false, call()
	}
	return step, run
}
