package v1alpha1

const (
	// ReasonWaitingForStorage is a reason for BidderFound=False: no guest is requested until the
	// contract's backups can be read.
	ReasonWaitingForStorage = "WaitingForStorage"
	// ReasonPredecessorLost is a reason for Restored=True: the replaced guest ended without a final
	// backup, so the new guest has an earlier backup.
	ReasonPredecessorLost = "PredecessorLost"
)
