package providertest

import "errors"

// errCrash simulates a crash of the process.
var errCrash = errors.New("crash")

// CrashAfter helps to implement Harness.Interrupt. It returns two functions:
//   - The provider must call step() after each durable change. After the given number of steps, the
//     next call of step() panics.
//   - The harness passes a provider call to run(), which reports whether that call crashed.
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
