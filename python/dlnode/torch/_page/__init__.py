"""What the live page shows of a cluster, which is one run to its user.

    _calls      records the calls in a logbook, and serves the page
    _results    the numbers among the results of a step, by the user's names
    _model      the layers and the optimizers that a step reaches
"""
