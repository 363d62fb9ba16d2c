package v1alpha1

// ComputeKindVM is the default computeKind of a contract, and the only supported one.
const ComputeKindVM = "vm"

// Conditions of deployments whose records were written by other software.
const (
	// ConditionRecordEnded is True once the record's status marks the deployment as ended. No
	// contract is requested from then on, and the record's status is left unchanged.
	ConditionRecordEnded = "RecordEnded"
	// ConditionContractsSupported is False while a requested contract has an unsupported
	// computeKind, and absent otherwise.
	ConditionContractsSupported = "ContractsSupported"

	// ReasonRecordEnded is the reason for RecordEnded=True, and for conditions that are False because of
	// it.
	ReasonRecordEnded = "Ended"
	// ReasonUnsupportedComputeKind is the reason for ContractsSupported=False.
	ReasonUnsupportedComputeKind = "UnsupportedComputeKind"
)
