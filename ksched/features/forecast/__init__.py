"""Show a trace's signals to plugins: their present values, and forecasts with the error that the experiment sets."""

TABLES = ()
