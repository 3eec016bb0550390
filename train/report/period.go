package report

// Period holds the scores of a period of a table that is learned in the order of time. They are those of the model
// before it has learned the period.
type Period struct {
	Number  int      `json:"period"`  // counts from 1, across all runs that continue each other
	From    string   `json:"from"`    // its earliest time
	To      string   `json:"to"`      // its latest time
	Rows    int      `json:"rows"`    // in the period
	Samples uint64   `json:"samples"` // the number of those that were scored
	Scores  []Number `json:"scores"`  // the loss and the metrics, in the order of Task.Scalars

	// LastGroup is the time at which its last row group begins. The range From..LastGroup excludes the period in a job.
	LastGroup string `json:"last_group"`

	// WeightedScores are Scores in which each row counts by its sample weight. Their loss has no regularization
	// penalty. They are nil if the rows have no weights.
	WeightedScores []Number `json:"weighted_scores,omitempty"`

	// Accepted reports that the job's periods.accept names one of its times.
	Accepted bool `json:"accepted,omitempty"`
}
