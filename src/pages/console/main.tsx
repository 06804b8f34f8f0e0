import "../parts/theme.css";
import { render } from "preact";
import { Cluster } from "./cluster/cluster.tsx";
import { Frame } from "./frame/frame.tsx";
import { Health } from "./health/health.tsx";
import { Keys } from "./keys/keys.tsx";
import { pollNodes } from "./node/nodes.ts";

pollNodes();
const page = document.getElementById("page");
if (page === null) throw new Error("the page has no #page element to render the console into");
page.textContent = "";
render(
  <Frame
    views={[
      { path: "", title: "Health", Content: Health },
      { path: "keys", title: "Keys", Content: Keys },
      { path: "cluster", title: "Cluster", Content: Cluster },
    ]}
  />,
  page,
);
