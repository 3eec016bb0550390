package report

import "fmt"

// Assessment compares a trained model with trivial baselines, and warns if the model is unlikely to be useful.
type Assessment struct {
	// Comparisons has one for each output with a built-in loss. If the accuracy on a rare class does not beat the
	// baseline, but the unweighted auc does, that follows.
	Comparisons []Comparison `json:"comparisons,omitempty"`
	// Probabilities has the log_loss and the auc of each classifier whose accuracy does not beat the baseline. They
	// decide whether there is a warning.
	Probabilities []Comparison `json:"probabilities,omitempty"`

	Warnings []string `json:"warnings,omitempty"` // human-readable; the wording can change between releases
	Notes    []string `json:"notes,omitempty"`    // like Warnings, but nothing is wrong
}

// Comparison holds a metric of a model, and the same metric of a baseline that ignores the inputs.
type Comparison struct {
	Metric   string `json:"metric"`   // [LAYER_][weighted_]NAME, such as accuracy, log_loss or root_mean_squared_error
	Split    string `json:"split"`    // train, validation or test
	Samples  int    `json:"samples"`  // number of samples in Model, which can be a random subset of the split
	Model    Number `json:"model"`    // the metric of the model
	Baseline Number `json:"baseline"` // the metric of the baseline
	Rule     string `json:"rule"`     // the baseline, such as "most frequent class", "mean" or "last value"
	Beats    bool   `json:"beats"`    // whether the error of the model is at least 5 % lower than that of the baseline
}

// String describes the comparison in one line.
func (c Comparison) String() string {
	return fmt.Sprintf("%s %.6g on %d %s samples, baseline %.6g (%s)", c.Metric, c.Model, c.Samples, c.Split, c.Baseline, c.Rule)
}

// BaselineText is like String, but starts with the baseline.
func (c Comparison) BaselineText() string {
	return fmt.Sprintf("%s %.6g (%s); the model has %.6g", c.Metric, c.Baseline, c.Rule, c.Model)
}
