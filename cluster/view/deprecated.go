package view

// Stand is the former name of StateVersion.
//
// Deprecated: use StateVersion.
type Stand = StateVersion

// Recall is the former name of Rollback.
//
// Deprecated: use Rollback.
type Recall = Rollback

// Over ended a joining node whose run was finished elsewhere.
//
// Deprecated: no machine emits this effect any more. The node copies the final state: see Machine.End.
type Over struct{ Fact Fact }

func (Over) effect() {}
