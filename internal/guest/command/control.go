package command

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/control"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

// maxConfiguration is the maximum size of a configuration. User data and Secrets are far smaller.
const maxConfiguration = 32 << 20

func configure(s streams, args []string) (int, error) {
	if err := parse(s, "configure", args, func(*flag.FlagSet) {}); err != nil {
		return 0, err
	}
	data, err := io.ReadAll(io.LimitReader(s.in, maxConfiguration+1))
	if err != nil {
		return 0, err
	}
	if len(data) > maxConfiguration {
		return 0, fmt.Errorf("the configuration must be at most %d MiB", maxConfiguration>>20)
	}
	var c guest.Configuration
	if err := json.Unmarshal(data, &c); err != nil {
		var syntax *json.SyntaxError
		if errors.As(err, &syntax) { // do not return err itself, because JSON errors can quote secrets from the input
			return 0, fmt.Errorf("the configuration is invalid or truncated JSON at byte %d", syntax.Offset)
		}
		return 0, errors.New("the configuration has a field of the wrong type")
	}
	return call(s, control.Request{Command: control.Configure, Configuration: &c})
}

func status(s streams, args []string) (int, error) {
	request := control.Request{Command: control.Status}
	if err := parse(s, "status", args, func(f *flag.FlagSet) {
		f.BoolVar(&request.Wait, "wait", false, "wait until the user data finishes")
	}); err != nil {
		return 0, err
	}
	return call(s, request)
}

func showLog(s streams, args []string) (int, error) {
	request := control.Request{Command: control.Log}
	if err := parse(s, "log", args, func(f *flag.FlagSet) {
		f.BoolVar(&request.Wait, "follow", false, "stream the log until the user data finishes")
	}); err != nil {
		return 0, err
	}
	return call(s, request)
}

func acknowledge(s streams, args []string) (int, error) {
	if err := parse(s, "acknowledge", args, func(*flag.FlagSet) {}); err != nil {
		return 0, err
	}
	return call(s, control.Request{Command: control.Acknowledge})
}

// end returns the implementation of the commands poweroff, halt and reboot. It ignores their flags,
// which control features that the agent does not have.
func end(reboot bool) command {
	return func(s streams, _ []string) (int, error) {
		return call(s, control.Request{Command: control.End, Reboot: reboot})
	}
}

// shutdown parses its arguments like shutdown(8), but shuts down immediately if no time is given.
func shutdown(s streams, args []string) (int, error) {
	request := control.Request{Command: control.End}
	for _, arg := range args {
		switch {
		case arg == "-c":
			request.Command = control.CancelEnd
		case arg == "-r" || arg == "--reboot":
			request.Reboot = true
		case strings.HasPrefix(arg, "-"):
		default:
			var err error
			if request.Minutes, err = userdata.ParseDelay(arg); err != nil {
				return 0, err
			}
			return call(s, request) // the remaining arguments are the wall message
		}
	}
	return call(s, request)
}

// call sends a request to this guest's agent. If request.Wait is true, this process exits as soon
// as the reader of its standard output disconnects.
func call(s streams, request control.Request) (int, error) {
	if out, ok := s.out.(*os.File); ok && request.Wait {
		go func() {
			for {
				gone := []unix.PollFd{{Fd: int32(out.Fd())}} // poll reports errors even if no events are requested
				if _, err := unix.Poll(gone, -1); err == nil {
					os.Exit(1)
				}
			}
		}()
	}
	return 0, control.Call(control.Socket, request, s.out)
}
