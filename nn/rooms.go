package nn

import "github.com/dlnode/dlnode/internal/compute/pages"

// rooms are the memory for outputs of operations in a workspace for predictions. A room is used again as soon as nobody needs
// what is in it, so a few are enough, and they stay in the cache.
//
//	training     conv ─► y1   norm ─► y2   activation ─► y3       all are kept for backward
//	prediction   conv ─► A    norm ─► B    activation ─► A
type rooms struct {
	size int // floats of one; 0 in a workspace for training
	all  [][]float32
	last []int // the last stage that takes the output of a stage

	// Of the operation at hand.
	stage int
	input []float32
}

func newRooms(size int, m *Model) rooms {
	r := rooms{size: max(size, 1), last: make([]int, len(m.stages))}
	for i, s := range m.stages {
		for _, from := range s.from {
			r.last[from] = i
		}
	}
	for _, h := range m.heads {
		r.last[h.stage] = len(m.stages)
	}
	r.last[len(m.stages)-1] = len(m.stages)
	return r
}

// output returns memory for n floats, all of which the operation at hand writes: its own, or that of a room.
func (w *Workspace) output(own []float32, n int) []float32 {
	if w.rooms.size == 0 {
		return own[:n]
	}
	for _, room := range w.rooms.all {
		if !w.needs(room) {
			return room[:n]
		}
	}
	room := pages.Float32s(w.rooms.size)
	w.rooms.all = append(w.rooms.all, room)
	return room[:n]
}

// needs reports whether a room has the input of the operation at hand, or an output that a stage will take.
func (w *Workspace) needs(room []float32) bool {
	if pages.Overlap(room, w.rooms.input) {
		return true
	}
	for i, s := range w.stages[:w.rooms.stage+1] {
		if w.rooms.last[i] >= w.rooms.stage && pages.Overlap(room, s.y) {
			return true
		}
	}
	return false
}
