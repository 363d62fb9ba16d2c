package kubectlinfra

import (
	"errors"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// backupLimitFlag is --max-backup-size. Its size is nil if the flag is omitted.
type backupLimitFlag struct{ size *resource.Quantity }

func (f *backupLimitFlag) add(flags *pflag.FlagSet) {
	flags.Var(f, "max-backup-size", "Limit for the guest's data, and for all its backups together, such as 200Gi. "+
		"Until you set it, it is 50Gi, and --storage raises it to twice the disk.")
}

func (f *backupLimitFlag) Set(text string) error {
	size, err := units.ParseSize(text)
	if err != nil {
		return err
	}
	if size.Value() < compute.MinBackupLimit || size.Value() > compute.MaxBackupLimit {
		return errors.New("use 1Mi to 1Pi")
	}
	f.size = &size
	return nil
}

func (f *backupLimitFlag) String() string {
	if f.size == nil {
		return ""
	}
	return f.size.String()
}

func (*backupLimitFlag) Type() string { return "size" }
