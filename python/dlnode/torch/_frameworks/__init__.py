"""What the front ends for Transformers and Lightning share.

The framework runs its own loop, and where that would compute a step, it gets the result of the nodes.

    _ahead        reads the batches of that loop ahead, and divides them into calls of a cluster
    _attributes   lets the loop and the step see other attributes of the same objects
"""
