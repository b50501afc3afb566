# In the root of the clone: docker build -f deploy/Dockerfile -t IMAGE .
FROM python:3.13-slim AS build
WORKDIR /src
COPY . .
# If your policy imports other packages, add them to this command.
RUN python -m venv /opt/ksched && /opt/ksched/bin/pip install --no-cache-dir -c constraints.txt ".[live,claims]"

FROM python:3.13-slim
COPY --from=build /opt/ksched /opt/ksched
ENV PATH=/opt/ksched/bin:$PATH HOME=/tmp PYTHONUNBUFFERED=1
USER 65534:65534
ENTRYPOINT ["ksched"]
