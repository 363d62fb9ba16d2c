package model

// MaxScriptBytes limits a contract's userData and data.prepare.
const MaxScriptBytes = 65536
