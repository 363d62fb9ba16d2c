package freespace

// MemoryForGuests returns how many bytes of a machine's memory its guests may use together. The rest is for the system,
// the service and its backups: a quarter, but between 768 MiB and 2 GiB, and never more than half.
func MemoryForGuests(total int64) int64 { return total - min(max(total/4, 768<<20), 2<<30, total/2) }
