package fast

import "slices"

// An output is final after the last step that writes or reads it. A run reports that at once, so that the caller can
// send a layer's gradient while the backward pass continues, and while it is still in the cache.

// reportFinal is the task that passes an output to Workspace.Final.
type reportFinal struct{ output int }

func (r reportFinal) run(w *Workspace) error {
	if w.Final != nil {
		w.Final(r.output)
	}
	return nil
}

// reportsAfter returns the reports of some outputs, by the step that they follow. It omits an output without elements.
// The places of all tensors must be resolved, and the first output has the home firstHome.
func reportsAfter(steps []*step, outputs []int, firstHome int) map[*step][]task {
	lastUse := map[int]*step{} // by home
	for _, s := range steps {
		for _, t := range slices.Concat(s.reads, s.writes) {
			lastUse[t.home] = s
		}
	}
	reports := map[*step][]task{}
	for _, output := range outputs {
		if s := lastUse[firstHome+output]; s != nil {
			reports[s] = append(reports[s], reportFinal{output})
		}
	}
	return reports
}
