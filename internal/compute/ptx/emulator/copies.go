package emulator

// A pendingCopy is a cp.async that has yet to arrive.
type pendingCopy struct {
	to, from []byte // to ends with zeros if from is shorter
	batch    int
}

// asyncCopy returns a form of cp.async. A copy spoils its target at once, and arrives as late as it may.
func (p *parser) asyncCopy(form string, operands []string) func(*thread) {
	switch form {
	case "commit_group":
		return func(t *thread) { t.batches++ }
	case "wait_group":
		latest := p.slot(operands[0])
		return func(t *thread) { t.awaitCopies(t.batches - int(t.r[latest])) }
	}
	target, targetOffset := p.address(operands[0])
	source, sourceOffset := p.address(operands[1])
	size, read := p.slot(operands[2]), p.slot(operands[len(operands)-1])
	return func(t *thread) {
		bytes := int(t.r[size])
		c := pendingCopy{to: part(t.shared, uint64(uint32(t.r[target]+targetOffset)), bytes, bytes), batch: t.batches}
		if t.r[read] > 0 {
			c.from = t.device.global(t.r[source]+sourceOffset, int(t.r[read]), bytes)
		}
		spoil(c.to)
		t.copies = append(t.copies, c)
	}
}

// awaitCopies completes the copies of the batches before one.
func (t *thread) awaitCopies(batch int) {
	for ; len(t.copies) > 0 && t.copies[0].batch < batch; t.copies = t.copies[1:] {
		c := t.copies[0]
		clear(c.to[copy(c.to, c.from):])
	}
}

func spoil(memory []byte) {
	for i := range memory {
		memory[i] = pattern
	}
}
