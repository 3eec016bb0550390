package allreduce

// Link is the former name of LinkCost.
//
// Deprecated: use LinkCost.
type Link = LinkCost

// Tree is treated as Ring.
//
// Deprecated: use Ring.
const Tree Algorithm = 3
