package compute

// MinBackupLimit and MaxBackupLimit are the range of data.maxSize in bytes.
const (
	MinBackupLimit = 1 << 20
	MaxBackupLimit = 1 << 50
)

// BackupLimitFor returns a value for data.maxSize with room for some bytes and their history. It is twice their
// number, rounded up to whole GiB.
func BackupLimitFor(bytes int64) int64 {
	const gib = 1 << 30
	return (2*min(bytes, MaxBackupLimit/2) + gib - 1) / gib * gib
}
