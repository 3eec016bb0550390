"""Translates a model into dlnode's own layers, by a table of classes. Begin with _job, which has these parts:

    _model                    the result of the translation, with its data and its state
    _inputs, _augment         the leading calls: preprocessing and augmentation
    _layers, _operations      the other calls as layers of the job, which _network collects
    _masks                    whether the job has Keras' masks
    _objectives, _optimizers  losses and metrics; the optimizer
    _obstacles                what affects training, but is not among the calls
    _check, _differences      the comparison with Keras on one batch; the warnings
    _plan                     the microbatch, or the batch for several machines
"""
