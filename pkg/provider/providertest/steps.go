package providertest

import "errors"

// errCrash simulates a crash of the process.
var errCrash = errors.New("crash")

// CrashAfter helps to implement Harness.Interrupt. It returns two functions. The provider must call
// the step function after each durable change, and that function panics after the given number of
// calls. The run function makes a provider call and reports whether the call crashed.
func CrashAfter(steps int) (step func(string), run func(order func() error) (crashed bool, err error)) {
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
