# An application that the guest builds, with its database. Set PASSWORD in .env, and run `kubectl infra deploy`.
services:
  web:
    build: .
    restart: unless-stopped
    ports: ["80:8000"]
    environment:
      DATABASE_URL: postgres://guestbook:${PASSWORD:?}@db/guestbook
    depends_on:
      db: {condition: service_healthy}
    healthcheck:
      test: [CMD, python, -c, "import urllib.request; urllib.request.urlopen('http://localhost:8000')"]
      interval: 5s
  db:
    image: postgres:17-alpine
    restart: unless-stopped
    environment:
      POSTGRES_USER: guestbook
      POSTGRES_PASSWORD: ${PASSWORD:?}
    volumes: [db:/var/lib/postgresql/data]
    healthcheck:
      test: [CMD, pg_isready, --host=127.0.0.1, --username=guestbook]
      interval: 5s
volumes:
  db:
