package userdata

import (
	"io/fs"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestPermissions(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]fs.FileMode{
		"0644": 0o644, "'0644'": 0o644, "'644'": 0o644, "'420'": 0o420, "0o600": 0o600, "'0o600'": 0o600, "null": 0o644,
		"420": 0o644, "493": 0o755, "384": 0o600, "256": 0o400, "2541": 0o4755, "0x1a4": 0o644,
		"644": 0o644, "755": 0o755, "4755": 0o4755, // read as octal, for compatibility with earlier releases
	} {
		plan, err := Parse([]byte("#cloud-config\nwrite_files:\n- path: etc/x\n  permissions: " + value))
		if err != nil || plan.Files[0].Permissions != want || plan.Files[0].Path != "/etc/x" {
			t.Errorf("%s: got %+v, %v, want mode %o", value, plan, err, want)
		}
	}
}

// In a user's cloud-config entry, field names can be written with hyphens or underscores. Booleans
// follow YAML 1.1.
func TestUserKeys(t *testing.T) {
	t.Parallel()
	plan, err := Parse([]byte(`#cloud-config
users:
- {name: app, ssh-authorized_keys: [key], no-create-home: yes, primary-group: web, lock-passwd: off, hashed-passwd: x, sudo: no}
power_state: {mode: poweroff, condition: no}
`))
	want := &Plan{Users: []User{{Name: "app", AuthorizedKeys: []string{"key"}, NoHome: true, PrimaryGroup: "web", Unlocked: true, PasswordHash: "x"}}}
	if diff := cmp.Diff(want, plan); diff != "" || err != nil {
		t.Errorf("%v\n%s", err, diff)
	}
}
