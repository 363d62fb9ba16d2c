package qemu

import (
	"os"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

func TestExcerptIsOneShortLineOfText(t *testing.T) {
	for output, want := range map[string]string{
		"\x1bc\x1b[?7l\x1b[2J\x1b[0mSeaBIOS\r\n\r\nNo  bootable device.\r\n": "SeaBIOS | No bootable device.",
		"\x1b]0;title\x07 \"a\\b\" \u202e\xff\x00\x1b":                       "0;title 'a b'",
		strings.Repeat("x", 5000) + "\npanic":                                "..." + strings.Repeat("x", maxExcerpt-8) + " | panic",
		"no disk\nKernel panic - not syncing: a\nCall Trace:\n":              "no disk | Kernel panic - not syncing: a",
		"\r\n": "",
	} {
		if got := excerpt([]byte(output)); got != want || printable.Quote(got) != got {
			t.Errorf("%.80q: got %q, want %q", output, got, want)
		}
	}
}

func TestWarningNamesWhatTheHostLacks(t *testing.T) {
	kvm, emulation := vm.Support{Accelerator: vm.KVM}, vm.Support{Accelerator: vm.Emulation, KVMError: os.ErrPermission}
	if w := (&host{kvm, true, true}).warning(); w != nil {
		t.Errorf("warning = %+v for a host with all features, want nil", w)
	}
	for h, want := range map[host][2]string{
		{emulation, true, true}:  {ReasonEmulated, "/dev/kvm"},
		{emulation, true, false}: {ReasonEmulated, "systemd"},
		{kvm, false, true}:       {ReasonUnconfined, "own user IDs"},
	} {
		if w := h.warning(); w == nil || w.Reason != want[0] || !strings.Contains(w.Message, want[1]) {
			t.Errorf("%+v: got %+v, want %q", h, w, want)
		}
	}
}
