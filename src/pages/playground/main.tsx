import "./polyfills.ts";
import "../parts/theme.css";
import "../parts/card.css";
import { render } from "preact";
import { App } from "./view/app.tsx";
import { Session } from "./view/play/session.ts";

const page = document.getElementById("page");
if (page === null) throw new Error("the page has no #page element to render the playground into");
page.textContent = "";
const session = new Session();
render(<App session={session} />, page);
addEventListener("hashchange", () => void session.follow(location.hash));
void session.follow(location.hash);
