FROM python:3.13-slim AS dependencies
RUN python -m venv /venv && /venv/bin/pip install --no-cache-dir 'psycopg[binary]==3.2.9'

FROM python:3.13-slim
COPY --from=dependencies /venv /venv
COPY --chmod=644 app.py /
USER nobody
STOPSIGNAL SIGINT
CMD ["/venv/bin/python", "/app.py"]
