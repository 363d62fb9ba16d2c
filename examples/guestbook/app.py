"""A guestbook. POST adds a line, and GET lists the last ones."""

import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg

DATABASE_URL: str = os.environ["DATABASE_URL"]


class Guestbook(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        with psycopg.connect(DATABASE_URL) as db:
            rows = db.execute("SELECT text FROM entries ORDER BY id DESC LIMIT 100").fetchall()
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.end_headers()
        self.wfile.write("".join(f"{text}\n" for (text,) in rows).encode())

    def do_POST(self) -> None:
        length = max(0, min(int(self.headers.get("Content-Length", 0)), 1000))
        with psycopg.connect(DATABASE_URL) as db:
            db.execute("INSERT INTO entries (text) VALUES (%s)", [self.rfile.read(length).decode(errors="replace")])
        self.do_GET()


with psycopg.connect(DATABASE_URL) as connection:
    connection.execute("CREATE TABLE IF NOT EXISTS entries (id serial PRIMARY KEY, text text NOT NULL)")
ThreadingHTTPServer(("", 8000), Guestbook).serve_forever()
