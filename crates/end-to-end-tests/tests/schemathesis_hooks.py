"""What schemathesis doesn't know of the API: how a body of the backups' media type is written."""

import schemathesis


@schemathesis.serializer("application/x-ndjson")
def lines(_context, value):
    return value if isinstance(value, bytes) else str(value).encode()
