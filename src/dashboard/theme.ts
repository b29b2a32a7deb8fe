/** The dark or light theme. It follows the system until the user chooses one. */
import { effect, signal } from "@preact/signals";

const SETTING = "troika.theme";
const light = matchMedia("(prefers-color-scheme: light)");

export type Theme = "dark" | "light";

const system = signal<Theme>(light.matches ? "light" : "dark");
const chosen = signal(localStorage.getItem(SETTING) as Theme | null);

export function theme(): Theme {
  return chosen.value ?? system.value;
}

export function switchTheme(): void {
  chosen.value = theme() === "dark" ? "light" : "dark";
  localStorage.setItem(SETTING, chosen.value);
}

export function applyTheme(): void {
  light.addEventListener("change", () => {
    system.value = light.matches ? "light" : "dark";
  });
  effect(() => {
    document.documentElement.dataset.theme = theme();
  });
}
