package qemu

import (
	"os"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
)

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
