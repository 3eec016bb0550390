package family

// Origin is what a run keeps of the published model that it starts from: all that is needed to load its weights and to export the result.
// A job holds it as JSON, so fields may be added but not changed.
type Origin struct {
	Name    string            `json:"name"`              // on the hub, or the last element of the directory's path
	Type    string            `json:"type"`              // model_type, or "timm"
	Head    Head              `json:"head"`              //
	Outputs int               `json:"outputs,omitempty"` // of the published classifier; 0 if there is none
	Labels  []string          `json:"labels,omitempty"`  // its names for them, if it has any
	Tensors []Tensor          `json:"tensors"`           //
	Dropped []string          `json:"dropped,omitempty"` // the published tensors that the model doesn't use, such as another head
	Files   map[string]string `json:"files"`             // the settings to export, by path; the tokenizer is part of the preprocessing
}
