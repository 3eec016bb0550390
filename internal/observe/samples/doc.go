// Package samples records example predictions during training. After each epoch, a Recorder runs the model on the same 16 validation
// samples and computes a confusion matrix. For chats it generates the answers to three prompts instead, also before training,
// or takes them from the final scores.
//
//	train.Observer.Epoch ─► Recorder ─┬─► Results ─► observe.Run ─► the page
//	                                  └─► samples.json in the run directory ─► Files ─► the page, also after the end
//
// The choice of samples and their previews depend only on the task, and predictions are bit-identical on all nodes. So any node can supply
// what another one has missed.
package samples
