package runner

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/launch/chart"
	"github.com/dlnode/dlnode/internal/observe/web"
	"github.com/dlnode/dlnode/observe/tensorboard"
	"github.com/dlnode/dlnode/train"
)

// writeEventFiles makes a node write event files for TensorBoard. The caller closes the writer after train.Run.
func (n *node) writeEventFiles() *tensorboard.Writer {
	settings, err := hyperparameters(n.Job.Canonical())
	if err != nil {
		n.cfg.Log.Warn("TensorBoard will not show the hyperparameters", "error", err)
	}
	w := tensorboard.New(tensorboard.Config{
		Dir:      n.cfg.Dir,
		Name:     n.Job.Name,
		Settings: settings,
		Pictures: epochImages,
		Log:      n.cfg.Log,
	})
	w.Attach(&n.watch)
	return w
}

const (
	sheetSamples = 4   // of which TensorBoard shows augmented versions
	maxClasses   = 100 // with more, the image of a confusion matrix would be huge
	maxLayers    = 12  // with more, the table of hyperparameters would have too many columns
)

// layerSettings are the settings of layers that are often varied.
var layerSettings = []string{"units", "filters", "rate", "activation"}

// hyperparameters returns the settings of a job, and those of its layers if there are few: "model[1].units".
func hyperparameters(canonical []byte) (map[string]any, error) {
	all, err := web.Settings(canonical)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"metrics", "numerics", "on_nonfinite"} { // these are no hyperparameters
		delete(all, name)
	}
	var j struct{ Model []map[string]any }
	if err := json.Unmarshal(canonical, &j); err != nil {
		return nil, err
	}
	if len(j.Model) <= maxLayers {
		for i, layer := range j.Model {
			addLayerSettings(all, i, layer)
		}
	}
	for name, value := range all {
		switch value.(type) {
		case float64, bool, string:
		default:
			all[name] = fmt.Sprint(value)
		}
	}
	return all, nil
}

// addLayerSettings adds those of layer i, which is its kind with its fields.
func addLayerSettings(all map[string]any, i int, layer map[string]any) {
	for _, fields := range layer {
		fields, _ := fields.(map[string]any)
		for name, value := range fields {
			if slices.Contains(layerSettings, name) {
				all[fmt.Sprintf("model[%d].%s", i, name)] = value
			}
		}
	}
}

// epochImages draws the TensorBoard images of an epoch: after the first one, augmented versions of a few samples,
// and after each the confusion matrix.
func epochImages(e train.EpochState) (all []tensorboard.Picture, err error) {
	if shape, _ := e.Task.Train.Info().Images(); e.Epoch.Epoch == 1 && isImage(shape) {
		sheet, err := chart.ContactSheet(e.Task.Train, e.Task.Job, sheetSamples)
		if err != nil {
			return nil, err
		}
		all = append(all, tensorboard.Picture{Tag: "samples/augmented", Image: sheet})
	}
	if n := len(e.Confusion); n > 0 && n <= maxClasses {
		title := fmt.Sprintf("epoch %d", e.Epoch.Epoch)
		if e.Task.Plan.Periods() != nil {
			title = "before the period was learned"
		}
		p, err := chart.Confusion(title, e.Confusion, e.Task.ClassNames())
		if err != nil {
			return nil, err
		}
		all = append(all, tensorboard.Picture{Validation: true, Tag: "confusion_matrix", Image: p.Image()})
	}
	return all, nil
}

// isImage reports whether samples of a shape look like images. Two dimensions can also be time steps and features.
func isImage(shape []int) bool {
	return len(shape) == 2 && shape[0] == shape[1] || len(shape) == 3 && (shape[2] == 1 || shape[2] == 3)
}
